why: The command start interrupts a drainstop, and the host gets its share back.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal]
event:
  - host 2 drainstop
  - 50 ms pass
  - host 2 start
  - 50 ms pass
plan:
  - '0 ms, host 2: Draining of connections started on host 2.'
  - '0 ms, host 2: Host 2 is converging (modified parameters): the weights of this host have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 1: Host 1 is converging (modified parameters): the weights of host 2 have changed. The previous map stays in use meanwhile.'
  - '5 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '5 ms, host 2: Host 2 converged with host 1.'
  - '50 ms, host 2: Draining of connections on host 2 was interrupted by start.'
  - '50 ms, host 2: Host 2 is converging (modified parameters): the weights of this host have changed. The previous map stays in use meanwhile.'
  - '50 ms, host 1: Host 1 is converging (modified parameters): the weights of host 2 have changed. The previous map stays in use meanwhile.'
  - '55 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '55 ms, host 2: Host 2 converged with host 1.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 30, 15 of them dirty; the rest: 60'
  host 2: 'converged; All 80-80 TCP: 30, 30 of them dirty; the rest: 0'
