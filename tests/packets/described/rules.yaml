why: >
  Rules match by protocol and inclusive port range, and a rule for the address takes precedence over one for all
  addresses. Other traffic goes to the default host, which is host 1.
given:
  hosts: 2
  host: 1
  vips: [192.0.2.10, 192.0.2.20]
  rules: [192.0.2.20 80 TCP Single, All 80-443 TCP Multiple, All 65535 UDP Multiple, All 0 Both Disabled]
then:
  - "198.51.100.7:40000 > 192.0.2.10:79 TCP SYN": accept default-host; default rule, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 2, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:443 TCP SYN": accept bucket-owner; rule 2, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:444 TCP SYN": accept default-host; default rule, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.20:80 TCP SYN": accept single-host; rule 1, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.20:81 TCP SYN": accept bucket-owner; rule 2, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:80 UDP": accept default-host; default rule, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:65535 UDP": accept bucket-owner; rule 3, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:65534 UDP": accept default-host; default rule, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:0 UDP": drop rule-disabled; rule 0, bucket 44 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:0 TCP SYN": drop rule-disabled; rule 0, bucket 44 of host 1
  - "198.51.100.7 > 192.0.2.10 SCTP": accept default-host; default rule, bucket 44 of host 1
