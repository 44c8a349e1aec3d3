why: ClusterEnforcedAntiAffinity makes every class strict.
nodes: 2
groups:
  DC1: NODE1
  DC2: NODE2
set:
  DC1: {AntiAffinityClassNames: dc}
  DC2: {AntiAffinityClassNames: dc}
  cluster: {ClusterEnforcedAntiAffinity: 1}
event: [NODE2 dies]
steps:
- NODE2 dies:
  - stop DC2 on NODE2
then:
  DC1: NODE1
  DC2: blocked, because NODE2 is down; NODE1 hosts DC1, which has strict anti-affinity with DC2
