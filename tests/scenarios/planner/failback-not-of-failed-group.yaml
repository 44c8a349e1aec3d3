why: A failed group does not fail back, because it would fail there too, or the evidence of its failure would be lost.
given:
  nodes: {NODE1: down, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE2, failback: true, preferred: [NODE1, NODE2], resources: {APP: {state: Failed}}}
event: [NODE1 returns]
plan: []
because: []
then: {SQL: NODE2}
