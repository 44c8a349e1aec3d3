why: Lowering a limit stops nothing. A rebalance corrects it.
nodes: 2
groups:
  A: NODE1
  B: NODE1
set:
  NODE1: {Limits: slots=2}
  NODE2: {Limits: slots=2}
  A: {Uses: slots=1, Priority: 1000}
  B: {Uses: slots=1}
event: [NODE1 gets Limits slots=1, rebalance, rebalance]
steps:
- NODE1 gets Limits slots=1: []
- rebalance:
  - 'stop A on NODE1, because rebalance: NODE1 has no slots free, and A needs 1'
  - start A on NODE2
- rebalance: []
then:
  A: NODE2
  B: NODE1
