why: Among equal candidates the node with the fewest groups wins. A rebalance evens out the load.
nodes: 3
groups:
  A: NODE1
  B: NODE1
  C: NODE1
  D: NODE2
  E: NODE2
  F: NODE2
event: [NODE1 dies, NODE1 returns, rebalance, rebalance]
steps:
- NODE1 dies:
  - stop A on NODE1
  - stop B on NODE1
  - stop C on NODE1
  - start A on NODE3
  - start B on NODE3
  - start C on NODE3
- NODE1 returns: []
- rebalance:
  - 'stop C on NODE3, because rebalance: NODE3 runs more groups than the new node'
  - 'stop D on NODE2, because rebalance: NODE2 runs more groups than the new node'
  - start C on NODE1
  - start D on NODE1
- rebalance: []
then:
  A: NODE3
  B: NODE3
  C: NODE1
  D: NODE1
  E: NODE2
  F: NODE2
