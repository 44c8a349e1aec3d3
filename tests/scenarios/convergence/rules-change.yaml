why: >
  New rules reach the hosts one by one. Until the last host has them, all keep the previous rules and report no error.
given:
  hosts: [1, 2, 3]
  rules: [All 80 TCP Multiple Single Equal]
  other: [All 80-90 TCP Multiple Single Equal, All 25 TCP Single]
event:
  - host 1 learns the other rules
  - 20 ms pass
  - host 2 learns the other rules
  - 20 ms pass
  - host 3 learns the other rules
  - 50 ms pass
plan:
  - '0 ms, host 1: The parameters of host 1 were reloaded.'
  - '0 ms, host 1: Host 1 is converging (modified rules): the rules or parameters have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 2: Host 2 is converging (number of rules): the configuration of host 1 conflicts with that of the others. The previous map stays in use meanwhile.'
  - '0 ms, host 3: Host 3 is converging (number of rules): the configuration of host 1 conflicts with that of the others. The previous map stays in use meanwhile.'
  - '20 ms, host 2: The parameters of host 2 were reloaded.'
  - '40 ms, host 3: The parameters of host 3 were reloaded.'
  - '45 ms, host 1: Host 1 converged as DEFAULT host with hosts 2, 3 as part of the cluster.'
  - '50 ms, host 2: Host 2 converged with hosts 1, 3.'
  - '50 ms, host 3: Host 3 converged with hosts 1, 2.'
then:
  host 1: 'converged as DEFAULT; All 25-25 TCP: 60, 60 of them dirty; All 80-90 TCP: 20, 20 of them dirty; the rest: 60, 60 of them dirty'
  host 2: 'converged; All 25-25 TCP: 0; All 80-90 TCP: 20, 20 of them dirty; the rest: 0'
  host 3: 'converged; All 25-25 TCP: 0; All 80-90 TCP: 20, 20 of them dirty; the rest: 0'
