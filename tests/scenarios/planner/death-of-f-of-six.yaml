why: The node list is A C E B D F. When F fails, its group goes to the next node in the list.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: F, preferred: [A, C, E], resources: {APP: }}
event: [F dies]
plan:
  - assign SQL to A
because:
  - F went down; A is the next preferred owner that can take it
then: {SQL: A}
