why: No host serves a rule that is disabled on all hosts.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal, All 25 TCP Single]
event:
  - host 1 disable 80
  - host 2 disable 80
  - 50 ms pass
plan:
  - '0 ms, host 1: Host 1 is converging (modified parameters): the weights of this host have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 2: Host 2 is converging (modified parameters): the weights of host 1 have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '5 ms, host 2: Host 2 converged with host 1.'
  - '5 ms, host 2: Host 2 is converging (modified parameters): the weights of this host have changed. The previous map stays in use meanwhile.'
  - '5 ms, host 1: Host 1 is converging (modified parameters): the weights of host 2 have changed. The previous map stays in use meanwhile.'
  - '10 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '15 ms, host 2: Host 2 converged with host 1.'
then:
  host 1: 'converged as DEFAULT; All 25-25 TCP: 60; All 80-80 TCP: 0; the rest: 60'
  host 2: 'converged; All 25-25 TCP: 0; All 80-80 TCP: 0; the rest: 0'
