why: The node list is A C E B D F. When D fails, its group goes to the next node in the list.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: D, preferred: [A, C, E], resources: {APP: }}
event: [D dies]
plan:
  - assign SQL to F
because:
  - D went down; F is the next node that can take it
then: {SQL: F}
