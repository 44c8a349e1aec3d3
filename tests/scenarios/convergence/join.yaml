why: A joining host gets its share within a few milliseconds, and no bucket moves between the other hosts.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal, All 25 TCP Single]
event:
  - host 3 starts
  - 50 ms pass
plan:
  - '0 ms, host 3: Cluster mode started with host id 3.'
  - '0 ms, host 1: Host 1 is converging (new member): host 3 joined. The previous map stays in use meanwhile.'
  - '0 ms, host 2: Host 2 is converging (new member): host 3 joined. The previous map stays in use meanwhile.'
  - '5 ms, host 1: Host 1 converged as DEFAULT host with hosts 2, 3 as part of the cluster.'
  - '10 ms, host 2: Host 2 converged with hosts 1, 3.'
  - '10 ms, host 3: Host 3 converged with hosts 1, 2.'
then:
  host 1: 'converged as DEFAULT; All 25-25 TCP: 60; All 80-80 TCP: 20; the rest: 60'
  host 2: 'converged; All 25-25 TCP: 0; All 80-80 TCP: 20; the rest: 0'
  host 3: 'converged; All 25-25 TCP: 0; All 80-80 TCP: 20, 20 of them dirty; the rest: 0'
