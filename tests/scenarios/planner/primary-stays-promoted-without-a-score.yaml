why: Scores only decide which replica is promoted. A running primary is not moved when its agent deletes its score.
given:
  nodes: {NODE1: up, NODE2: up}
  groups:
    COPIES: {parallel: 0, at: [NODE1, NODE2], resources: {DB: {agent: Stateful}}}
    MAIN: {owner: NODE1, resources: {LEAD: {promotes: DB, scores: {NODE1: -1, NODE2: 5}}}}
plan: []
because: []
then: {MAIN: NODE1, COPIES#1: NODE1, COPIES#2: NODE2}
