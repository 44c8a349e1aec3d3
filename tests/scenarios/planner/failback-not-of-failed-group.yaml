why: A failed group stays, for it would fail there too or lose its traces.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: {state: Failed}}}
event: [NODE1 returns]
plan: []
because: []
then: {SQL: NODE2}
