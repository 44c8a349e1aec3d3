why: Dependents restart after their provider has failed over.
nodes: 3
groups:
  WEB: NODE3
  APP: NODE2
  DB: NODE1
set:
  APP: {FirmDependencies: DB}
  WEB: {FirmDependencies: APP}
event: [NODE1 dies]
steps:
- NODE1 dies:
  - stop DB on NODE1
  - stop WEB on NODE3, because it depends on APP, which has to stop
  - start DB on NODE2
  - stop APP on NODE2, because it depends on DB, which has lost its node
  - start APP on NODE2
  - start WEB on NODE3
then:
  WEB: NODE3
  APP: NODE2
  DB: NODE2
