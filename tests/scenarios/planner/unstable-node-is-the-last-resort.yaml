why: An unstable node takes a group that no other node can take.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE2, NODE3]}
event: [NODE2 stalls 3 times every 1 h, NODE3 is paused, NODE1 dies]
plan:
  - assign SQL to NODE2
because:
  - NODE1 went down; NODE2 is the next preferred owner that can take it; but NODE2 has stalled 3 times, and is avoided until 2026-01-02 17:00:00 UTC
then: {SQL: NODE2}
