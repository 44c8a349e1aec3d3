why: A starting group gives its preferred owner ten seconds to get an attribute that another node already has.
nodes: 3
groups:
  A: {owner: NODE1, wanted: false, preferred: [NODE1]}
  B: {owner: NODE3, wanted: false, preferred: [NODE3]}
set:
  A: {NodeConditions: pingd>0}
  B: {NodeConditions: pingd>0}
event: [[A is started, B is started], NODE2 sets pingd to 1, NODE1 sets pingd to 1, 10 seconds pass]
steps:
- A is started, B is started: []
- NODE2 sets pingd to 1: []
- NODE1 sets pingd to 1:
  - start A on NODE1
- 10 seconds pass:
  - start B on NODE2
then:
  A: NODE1
  B: NODE2
