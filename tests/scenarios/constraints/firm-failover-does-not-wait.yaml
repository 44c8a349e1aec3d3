why: A failover does not wait for dependents on other nodes.
nodes: 3
groups:
  WEB: NODE3
  APP: NODE2
  DB: NODE1
set:
  APP: {FirmDependencies: DB}
  WEB: {FirmDependencies: APP}
event: [[APP hangs, db is down, db fails]]
steps:
- APP hangs, db is down, db fails:
  - stop DB on NODE1
  - stop WEB on NODE3, because it depends on APP, which has to stop
  - start DB on NODE2
then:
  WEB: waiting, because it depends on APP, which is moving or restarting
  APP: NODE2
  DB: NODE2
