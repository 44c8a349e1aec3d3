why: A provider that was only suspended does not restart its dependents.
nodes: 3
groups:
  WEB: NODE3
  APP: NODE2
  DB: NODE1
set:
  APP: {FirmDependencies: DB}
  WEB: {FirmDependencies: APP}
event: [NODE1 rejoins]
steps:
- NODE1 rejoins:
  - stop DB on NODE1
  - start DB on NODE1
then:
  WEB: NODE3
  APP: NODE2
  DB: NODE1
