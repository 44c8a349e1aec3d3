why: The node list is A C E B D F; the death of B leads to the next node in it.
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
