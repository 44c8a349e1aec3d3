why: The node list is A C E B D F. When B fails, its group goes to the next node in the list.
given:
  nodes: {A: up, B: up, C: up, D: up, E: up, F: up}
  groups:
    SQL: {owner: B, preferred: [A, C, E], resources: {APP: }}
event: [B dies]
plan:
  - assign SQL to D
because:
  - B went down; D is the next node that can take it
then: {SQL: D}
