why: A group that fits nowhere stays where it is, with the figures.
nodes: 2
groups:
  A: {owner: NODE1, wanted: false}
set:
  NODE1: {Limits: memory=64}
  NODE2: {Limits: memory=64}
  A: {Uses: memory=128}
event: [A is started]
steps:
- A is started: []
then:
  A: blocked, because NODE1 has 64 of 64 memory free, and A needs 128; NODE2 has 64 of 64 memory free, and A needs 128
