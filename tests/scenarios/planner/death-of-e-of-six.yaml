why: The node list is A C E B D F. When E fails, its group goes to the next node in the list.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: E, preferred: [A, C, E], resources: {APP: }}
event: [E dies]
plan:
  - assign SQL to B
because:
  - E went down; B is the next node that can take it
then: {SQL: B}
