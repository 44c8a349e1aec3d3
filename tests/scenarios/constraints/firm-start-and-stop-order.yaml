why: Starting a dependent starts its providers first. Stopping a provider stops its dependents first, and they stay wanted.
nodes: 3
groups:
  WEB: {owner: NODE3, wanted: false}
  APP: {owner: NODE2, wanted: false}
  DB: {owner: NODE1, wanted: false}
set:
  APP: {FirmDependencies: DB}
  WEB: {FirmDependencies: APP}
event: [WEB is started, DB is wanted offline]
steps:
- WEB is started:
  - start DB on NODE1
  - start APP on NODE2
  - start WEB on NODE3
- DB is wanted offline:
  - stop WEB on NODE3, because it depends on APP, which has to stop
  - stop APP on NODE2, because it depends on DB, which is set to offline
  - stop DB on NODE1
then:
  WEB: blocked, because it depends on APP, which cannot start
  APP: blocked, because it depends on DB, which is set to offline
  DB: offline
