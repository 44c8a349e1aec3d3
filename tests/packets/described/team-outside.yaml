why: The outer side of a firewall team balances the traffic that clients send through it, by client address.
given: {hosts: 2, transit: true}
then:
  - "198.51.100.7:1000 > 203.0.113.80:80 TCP SYN": accept bucket-owner; rule 0, bucket 44 of host 1
  - "198.51.100.8:1000 > 203.0.113.80:80 TCP SYN": drop bucket-of-another; rule 0, bucket 17 of host 2
  - "198.51.100.7 > 203.0.113.80 ICMP icmp=8": accept bucket-owner; rule 0, bucket 44 of host 1
  - "198.51.100.7:1000 > 203.0.113.80:80 TCP SYN mac=own": pass other-address
  - "198.51.100.7:1000 > 192.0.2.1:80 TCP SYN": pass dedicated-address
  - "198.51.100.7 > 224.0.0.5 ICMP icmp=8": pass other-address
