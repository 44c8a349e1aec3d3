why: A planned move waits for a dependent that does not stop.
nodes: 3
groups:
  WEB: NODE3
  APP: NODE2
  DB: NODE1
set:
  APP: {FirmDependencies: DB}
  WEB: {FirmDependencies: APP}
event: [[APP hangs, DB moves to NODE2], APP continues]
steps:
- APP hangs, DB moves to NODE2:
  - stop WEB on NODE3, because it depends on APP, which has to stop
- APP continues:
  - stop APP on NODE2, because it depends on DB, which is moving
  - stop DB on NODE1, because ada moved it
  - start DB on NODE2
  - start APP on NODE2
  - start WEB on NODE3
then:
  WEB: NODE3
  APP: NODE2
  DB: NODE2
