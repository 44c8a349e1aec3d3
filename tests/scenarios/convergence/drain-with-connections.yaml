why: A draining host keeps its connections and accepts no new ones. Their buckets are dirty on the new owner.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal]
event:
  - host 2 has connections in 1 3 5
  - host 2 drainstop
  - 50 ms pass
  - host 2 has connections in 1
  - 200 ms pass
plan:
  - '0 ms, host 2: Draining of connections started on host 2.'
  - '0 ms, host 2: Host 2 is converging (modified parameters): the weights of this host have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 1: Host 1 is converging (modified parameters): the weights of host 2 have changed. The previous map stays in use meanwhile.'
  - '5 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '5 ms, host 2: Host 2 converged with host 1.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 60, 1 of them dirty; the rest: 60'
  host 2: 'draining; All 80-80 TCP: 0; the rest: 0'
