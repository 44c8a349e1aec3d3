why: The spare takes one group. A second one of equal priority waits until a node returns.
nodes: 3
groups:
  A: NODE1
  B: NODE2
set:
  NODE1: {Limits: slots=1}
  NODE2: {Limits: slots=1}
  NODE3: {Limits: slots=1}
  A: {Uses: slots=1}
  B: {Uses: slots=1}
event: [NODE1 dies, NODE2 dies, NODE1 returns, NODE1 dies]
steps:
- NODE1 dies:
  - stop A on NODE1
  - start A on NODE3
- NODE2 dies:
  - stop B on NODE2
- NODE1 returns:
  - start B on NODE1
- NODE1 dies:
  - stop B on NODE1
then:
  A: NODE3
  B: blocked, because NODE1 is down; NODE2 is down; NODE3 has no slots free, and B needs 1
