why: A failure restarts the dependents even if the same report shows the provider online again.
nodes: 3
groups:
  WEB: NODE3
  APP: NODE2
  DB: NODE1
set:
  APP: {FirmDependencies: DB}
  WEB: {FirmDependencies: APP}
event: [db crashes and restarts]
steps:
- db crashes and restarts:
  - stop WEB on NODE3, because it depends on APP, which has to stop
  - stop APP on NODE2, because it depends on DB, which has failed
  - start APP on NODE2
  - start WEB on NODE3
then:
  WEB: NODE3
  APP: NODE2
  DB: NODE1
