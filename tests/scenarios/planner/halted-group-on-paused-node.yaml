why: Nothing is started by command on a paused node, so nobody proposes it again and again.
given:
  nodes: {NODE1: paused, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, halted: true, resources: {APP: {state: Failed}}}
plan: []
because: []
then: {SQL: NODE1}
