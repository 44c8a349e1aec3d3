why: >
  An open connection stays on this host until it closes, even if its bucket moves to host 2. New connections go to host
  2, including one that reuses the same port.
given: {hosts: 1, rules: [All 80 TCP Multiple None]}
then:
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 0, bucket 25 of host 1
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 25 of host 1
  - "198.51.100.7:2000 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 0, bucket 36 of host 1
  - "198.51.100.7:3000 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 0, bucket 55 of host 1
  - "198.51.100.7:4000 > 192.0.2.10:80 TCP ACK": accept bucket-owner; rule 0, bucket 34 of host 1
  - load: {owner: 2}
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 25 of host 2
  - "198.51.100.7:2000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 36 of host 2
  - "198.51.100.7:4000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 34 of host 2
  - "198.51.100.7:5000 > 192.0.2.10:80 TCP ACK": drop bucket-of-another; rule 0, bucket 12 of host 2
  - "198.51.100.7:5000 > 192.0.2.10:80 TCP SYN": drop bucket-of-another; rule 0, bucket 12 of host 2
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP FIN ACK": accept known-connection; rule 0, bucket 25 of host 2
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 25 of host 2
  - "198.51.100.7:2000 > 192.0.2.10:80 TCP RST": accept known-connection; rule 0, bucket 36 of host 2
  - "198.51.100.7:2000 > 192.0.2.10:80 TCP ACK": drop bucket-of-another; rule 0, bucket 36 of host 2
  - "198.51.100.7:4000 > 192.0.2.10:80 TCP SYN": drop bucket-of-another; rule 0, bucket 34 of host 2
  - "198.51.100.7:4000 > 192.0.2.10:80 TCP ACK": drop bucket-of-another; rule 0, bucket 34 of host 2
  - wait_ms: 30000
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 25 of host 2
  - "198.51.100.7:3000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 55 of host 2
  - wait_ms: 60001
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": drop bucket-of-another; rule 0, bucket 25 of host 2
  - "198.51.100.7:3000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 55 of host 2
  - wait_ms: 86400001
  - "198.51.100.7:3000 > 192.0.2.10:80 TCP ACK": drop bucket-of-another; rule 0, bucket 55 of host 2
