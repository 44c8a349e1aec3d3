why: A second machine with the same host id never converges. The first continues, and every host reports both.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal]
event:
  - another host 2 starts
  - 600 ms pass
plan:
  - '0 ms, another host 2: Cluster mode started with host id 2.'
  - '500 ms, host 1: Host id 2 is used by two hosts, mac2 (0.0.0.0) and mac102 (0.0.0.0); give one of them a different priority.'
  - '500 ms, host 2: Host id 2 is used by two hosts, this one (0.0.0.0) and mac102 (0.0.0.0); give one of them a different priority.'
  - '505 ms, another host 2: Host id 2 is used by two hosts, this one (0.0.0.0) and mac2 (0.0.0.0); give one of them a different priority.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 30; the rest: 60'
  host 2: 'converged; All 80-80 TCP: 30; the rest: 0'
  another host 2: converging (Host id 2 is used by two hosts, this one (0.0.0.0) and mac2 (0.0.0.0); give one of them a different priority)
