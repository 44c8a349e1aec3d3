why: Soft anti-affinity holds at the first start, and the later arrival leaves when a node returns.
nodes: 2
groups:
  DC1: {owner: NODE1, wanted: false}
  DC2: {owner: NODE1, wanted: false}
set:
  DC1: {AntiAffinityClassNames: dc}
  DC2: {AntiAffinityClassNames: dc}
event: [[DC1 is started, DC2 is started], NODE1 dies, NODE1 returns]
steps:
- DC1 is started, DC2 is started:
  - start DC1 on NODE1
  - start DC2 on NODE2
- NODE1 dies:
  - stop DC1 on NODE1
  - start DC1 on NODE2
- NODE1 returns:
  - stop DC1 on NODE2, because it has anti-affinity with DC2, and NODE1 is free
  - start DC1 on NODE1
then:
  DC1: NODE1
  DC2: NODE2
