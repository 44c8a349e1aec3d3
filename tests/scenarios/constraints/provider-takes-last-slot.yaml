why: A waiting dependent gives its room to its own provider.
nodes: 2
groups:
  DB: NODE1
  APP: NODE2
set:
  NODE1: {Limits: slots=1}
  NODE2: {Limits: slots=1}
  DB: {Uses: slots=1}
  APP: {Uses: slots=1, FirmDependencies: DB}
event: [NODE1 dies]
steps:
- NODE1 dies:
  - stop DB on NODE1
  - stop APP on NODE2, because it depends on DB, which has lost its node
  - start DB on NODE2
then:
  DB: NODE2
  APP: blocked, because NODE1 is down; NODE2 has no slots free, and APP needs 1
