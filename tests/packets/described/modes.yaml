why: Host 2 of two accepts its buckets of a Multiple rule, and nothing of a Single or a Disabled rule.
given: {hosts: 2, host: 2, rules: [All 80 TCP Multiple None, All 25 TCP Single, All 23 Both Disabled]}
then:
  - "198.51.100.7:40000 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 2, bucket 41 of host 2
  - "198.51.100.7:40001 > 192.0.2.10:80 TCP SYN": drop bucket-of-another; rule 2, bucket 22 of host 1
  - "198.51.100.7:40002 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 2, bucket 41 of host 2
  - "198.51.100.7:40003 > 192.0.2.10:80 TCP SYN": drop bucket-of-another; rule 2, bucket 50 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:25 TCP SYN": drop not-single-host; rule 1, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:23 TCP SYN": drop rule-disabled; rule 0, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:23 UDP": drop rule-disabled; rule 0, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:99 TCP SYN": drop not-default-host; default rule, bucket 44 of host 1
  - load: {owner: 0}
  - "198.51.100.7:40000 > 192.0.2.10:80 TCP SYN": drop nobody-owns; rule 2, bucket 41 of host 0
