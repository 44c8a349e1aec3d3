why: >
  The inner side sees the servers' replies and swaps source and destination, so every reply falls into the same bucket
  as the client's request on the outer side (team-outside.yaml).
given: {hosts: 2, transit: true, reverse: true}
then:
  - "203.0.113.80:80 > 198.51.100.7:1000 TCP SYN ACK": accept bucket-owner; rule 0, bucket 44 of host 1
  - "203.0.113.80:80 > 198.51.100.8:1000 TCP SYN ACK": drop bucket-of-another; rule 0, bucket 17 of host 2
  - "203.0.113.80 > 198.51.100.7 ICMP icmp=0": accept bucket-owner; rule 0, bucket 44 of host 1
  - "203.0.113.80:80 > 192.0.2.1:1000 TCP ACK": pass dedicated-address
