why: >
  Host 2 has taken over buckets in which host 1 still has connections. It accepts opening packets and its own
  connections, and silently leaves the rest to host 1. UDP and ICMP follow the new owner immediately.
given: {hosts: 1, host: 2, owner: 2, dirty: true, filter_icmp: true}
then:
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": drop dirty-bucket; rule 0, bucket 44 of host 2
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP RST": drop dirty-bucket; rule 0, bucket 44 of host 2
  - "198.51.100.7:2000 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 0, bucket 44 of host 2
  - "198.51.100.7:2000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 44 of host 2
  - "198.51.100.7:2000 > 192.0.2.10:80 UDP": accept bucket-owner; rule 0, bucket 44 of host 2
  - "198.51.100.7 > 192.0.2.10 ICMP icmp=8": accept bucket-owner; rule 0, bucket 44 of host 2
  - "203.0.113.1 > 192.0.2.10 ICMP quote=198.51.100.7/2000": accept known-connection; rule 0, bucket 44 of host 2
  - "203.0.113.1 > 192.0.2.10 ICMP quote=198.51.100.7/1000": drop dirty-bucket; rule 0, bucket 44 of host 2
  - load: {dirty: false}
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": accept bucket-owner; rule 0, bucket 44 of host 2
