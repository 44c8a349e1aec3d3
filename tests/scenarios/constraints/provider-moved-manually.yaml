why: The planner does not undo a manual move that has stopped a dependent. It names the remedy.
nodes: 2
groups: {DB: NODE1, APP: {owner: NODE1, possible: [NODE1]}}
set:
  APP: {FirmLocalDependencies: DB}
event: [DB moves to NODE2]
steps:
- DB moves to NODE2:
  - stop APP on NODE1, because it depends on DB, which is moving
  - stop DB on NODE1, because ada moved it
  - start DB on NODE2
then:
  DB: NODE2
  APP: 'blocked, because it must run together with DB, which is on NODE2; NODE2 is not a possible owner of app; a manual move caused this, and it can run after: cluster group move DB NODE1'
