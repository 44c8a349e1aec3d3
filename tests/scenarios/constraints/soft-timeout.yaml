why: A group waits five minutes for a soft provider that does not finish starting.
nodes: 2
groups:
  APP: {owner: NODE2, wanted: false}
  DB: {owner: NODE1, wanted: false}
set:
  APP: {SoftDependencies: DB}
event: [[DB hangs, DB is started, APP is started], 4 minutes pass, 1 minutes pass]
steps:
- DB hangs, DB is started, APP is started: []
- 4 minutes pass: []
- 1 minutes pass:
  - start APP on NODE2
then:
  APP: NODE2
  DB: down
