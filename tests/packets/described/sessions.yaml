why: >
  A PPTP tunnel follows its control connection. All packets of an IPsec session (IKE, ESP, AH, and their UDP
  encapsulation) stay on one host, even if the bucket moves. A client that negotiates a new session goes to the current
  owner.
given: {hosts: 1, rules: [All 0-65535 Both Multiple None]}
then:
  - "198.51.100.7:1000 > 192.0.2.10:1723 TCP SYN": accept bucket-owner; rule 0, bucket 44 of host 1
  - "198.51.100.7 > 192.0.2.10 GRE": accept known-session; rule 0, bucket 44 of host 1
  - "198.51.100.9:500 > 192.0.2.10:500 UDP ike=opens": accept bucket-owner; rule 0, bucket 41 of host 1
  - "198.51.100.9:500 > 192.0.2.10:500 UDP ike=goes": accept known-session; rule 0, bucket 41 of host 1
  - "198.51.100.9 > 192.0.2.10 ESP": accept known-session; rule 0, bucket 41 of host 1
  - "198.51.100.9 > 192.0.2.10 AH": accept known-session; rule 0, bucket 41 of host 1
  - load: {owner: 2}
  - "198.51.100.7 > 192.0.2.10 GRE": accept known-session; rule 0, bucket 44 of host 2
  - "198.51.100.9:4500 > 192.0.2.10:4500 UDP ike=goes": accept known-session; rule 0, bucket 41 of host 2
  - "198.51.100.9 > 192.0.2.10 ESP": accept known-session; rule 0, bucket 41 of host 2
  - "198.51.100.8 > 192.0.2.10 GRE": drop bucket-of-another; rule 0, bucket 17 of host 2
  - "198.51.100.8 > 192.0.2.10 ESP": drop bucket-of-another; rule 0, bucket 17 of host 2
  - "198.51.100.9:4500 > 192.0.2.10:4500 UDP ike=opens": drop bucket-of-another; rule 0, bucket 41 of host 2
  - "198.51.100.9 > 192.0.2.10 ESP": drop bucket-of-another; rule 0, bucket 41 of host 2
  - "198.51.100.7:1001 > 192.0.2.10:1723 TCP SYN": drop bucket-of-another; rule 0, bucket 44 of host 2
  - "198.51.100.7 > 192.0.2.10 GRE": drop bucket-of-another; rule 0, bucket 44 of host 2
  - load: {host: 2, owner: 2, dirty: true}
  - "198.51.100.7 > 192.0.2.10 GRE": drop dirty-bucket; rule 0, bucket 44 of host 2
  - "198.51.100.7:1002 > 192.0.2.10:1723 TCP SYN": accept bucket-owner; rule 0, bucket 44 of host 2
  - "198.51.100.7 > 192.0.2.10 GRE": accept known-session; rule 0, bucket 44 of host 2
  - "198.51.100.5:500 > 192.0.2.10:500 UDP ike=goes": drop dirty-bucket; rule 0, bucket 55 of host 2
  - "198.51.100.5:500 > 192.0.2.10:500 UDP ike=opens": accept bucket-owner; rule 0, bucket 55 of host 2
  - "198.51.100.5 > 192.0.2.10 ESP": accept known-session; rule 0, bucket 55 of host 2
