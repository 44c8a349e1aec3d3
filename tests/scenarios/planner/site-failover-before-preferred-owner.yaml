why: A failover stays in the site even if the next preferred owner is in the other one.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    SQL: {owner: N1, preferred: [N1, S1], resources: {APP: }}
event: [N1 dies]
plan:
  - assign SQL to N2
because:
  - N1 went down; N2 is the only node in site North that can take it
then: {SQL: N2}
