why: The lower priority leaves, and a manual move onto the same node is not undone.
nodes: 3
groups:
  DC1: NODE1
  DC2: NODE2
set:
  DC1: {AntiAffinityClassNames: dc, Priority: 3000}
  DC2: {AntiAffinityClassNames: dc}
event: [[NODE3 dies, NODE1 dies], NODE1 returns, DC1 moves to NODE1, NODE3 returns]
steps:
- NODE3 dies, NODE1 dies:
  - stop DC1 on NODE1
  - start DC1 on NODE2
- NODE1 returns:
  - stop DC2 on NODE2, because it has anti-affinity with DC1, and NODE1 is free
  - start DC2 on NODE1
- DC1 moves to NODE1:
  - stop DC1 on NODE2, because ada moved it
  - start DC1 on NODE1
- NODE3 returns: []
then:
  DC1: NODE1
  DC2: NODE1
