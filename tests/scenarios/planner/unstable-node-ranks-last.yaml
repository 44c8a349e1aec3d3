why: A node that stalls every night is passed over, although it is the next preferred owner.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3]}
event: [NODE2 stalls 3 times every 24 h, NODE1 dies]
plan:
  - assign SQL to NODE3
because:
  - NODE1 went down; NODE3 is the next preferred owner that can take it; NODE2 has stalled 3 times, and is avoided until 2026-01-05 14:00:00 UTC
then: {SQL: NODE3}
