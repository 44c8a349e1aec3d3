why: A paused node refuses online commands, so the planner does not keep proposing one for a halted group there.
given:
  nodes: {NODE1: paused, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, halted: true, resources: {APP: {state: Failed}}}
plan: []
because: []
then: {SQL: NODE1}
