why: A different number of rules is reported with its own message.
given:
  hosts: [1]
  rules: [All 80 TCP Multiple Single Equal, All 25 TCP Single]
  other: [All 80 TCP Multiple Single Equal]
event:
  - host 2 starts with other rules
  - 600 ms pass
plan:
  - '0 ms, host 2: Cluster mode started with host id 2.'
  - '500 ms, host 1: Hosts 1 and 2 have conflicting numbers of port rules, 2 and 1; give both the same rules.'
  - '600 ms, host 2: Hosts 2 and 1 have conflicting numbers of port rules, 1 and 2; give both the same rules.'
then:
  host 1: 'converged as DEFAULT; All 25-25 TCP: 60; All 80-80 TCP: 60; the rest: 60'
  host 2: converging (Hosts 2 and 1 have conflicting numbers of port rules, 1 and 2; give both the same rules)
