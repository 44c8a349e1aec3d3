why: Dependents wait on their nodes for a failed provider, however long that takes.
nodes: 3
groups:
  WEB: NODE3
  APP: NODE2
  DB: NODE1
set:
  APP: {FirmDependencies: DB}
  WEB: {FirmDependencies: APP}
event: [db is down, 2 hours pass]
steps:
- db is down:
  - stop DB on NODE1
  - stop WEB on NODE3, because it depends on APP, which has to stop
  - stop APP on NODE2, because it depends on DB, which has failed
- 2 hours pass: []
then:
  WEB: blocked, because it depends on APP, which cannot start
  APP: blocked, because it depends on DB, which has failed
  DB: down
