why: Dependents stop before a planned move or restart of their provider, and start again on their own nodes.
nodes: 3
groups:
  WEB: NODE3
  APP: NODE2
  DB: NODE1
set:
  APP: {FirmDependencies: DB}
  WEB: {FirmDependencies: APP}
event: [DB moves to NODE2, DB is restarted]
steps:
- DB moves to NODE2:
  - stop WEB on NODE3, because it depends on APP, which has to stop
  - stop APP on NODE2, because it depends on DB, which is moving
  - stop DB on NODE1, because ada moved it
  - start DB on NODE2
  - start APP on NODE2
  - start WEB on NODE3
- DB is restarted:
  - stop WEB on NODE3, because it depends on APP, which has to stop
  - stop APP on NODE2, because it depends on DB, which is restarting
  - stop DB on NODE2
  - start DB on NODE2
  - start APP on NODE2
  - start WEB on NODE3
then:
  WEB: NODE3
  APP: NODE2
  DB: NODE2
