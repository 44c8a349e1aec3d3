why: A rule that is drained on a host gets no new clients there. Other rules are not affected.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal, All 443 TCP Multiple Single Equal]
event:
  - host 1 drain 80
  - 50 ms pass
plan:
  - '0 ms, host 1: Host 1 is converging (modified parameters): the weights of this host have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 2: Host 2 is converging (modified parameters): the weights of host 1 have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '5 ms, host 2: Host 2 converged with host 1.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 0; All 443-443 TCP: 30; the rest: 60'
  host 2: 'converged; All 80-80 TCP: 60, 30 of them dirty; All 443-443 TCP: 30; the rest: 0'
