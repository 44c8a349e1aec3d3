why: A host's share follows its weight, and a change moves as few buckets as possible.
given:
  hosts: [1, 2, 3]
  rules: [All 80 TCP Multiple Single Equal]
event:
  - host 1 weighs 100 on 80
  - 50 ms pass
plan:
  - '0 ms, host 1: The parameters of host 1 were reloaded.'
  - '0 ms, host 1: Host 1 is converging (modified parameters): the weights of this host have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 2: Host 2 is converging (modified parameters): the weights of host 1 have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 3: Host 3 is converging (modified parameters): the weights of host 1 have changed. The previous map stays in use meanwhile.'
  - '5 ms, host 1: Host 1 converged as DEFAULT host with hosts 2, 3 as part of the cluster.'
  - '10 ms, host 2: Host 2 converged with hosts 1, 3.'
  - '10 ms, host 3: Host 3 converged with hosts 1, 2.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 30, 10 of them dirty; the rest: 60'
  host 2: 'converged; All 80-80 TCP: 15; the rest: 0'
  host 3: 'converged; All 80-80 TCP: 15; the rest: 0'
