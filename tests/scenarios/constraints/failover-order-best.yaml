why: With FailoverOrder=best, a group goes to its most preferred node on which it has not just failed.
nodes: 3
groups:
  A: {owner: NODE2, preferred: [NODE1, NODE2]}
set:
  A: {FailoverOrder: best}
event: [[a is down, a fails], 1 minutes pass, [a is down, a fails], NODE3 dies]
steps:
- a is down, a fails:
  - stop A on NODE2
  - start A on NODE1
- 1 minutes pass: []
- a is down, a fails:
  - stop A on NODE1
  - start A on NODE3
- NODE3 dies:
  - stop A on NODE3
  - start A on NODE1
then:
  A: NODE1
