why: A better replica in the other site is promoted before a worse one in the same site.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  groups:
    DB: {parallel: 0, at: [N1, N2, S1, S2], resources: {COPY: }}
    MAIN: {owner: N2, resources: {LEAD: {promotes: COPY, scores: {N1: 4, S1: 5, S2: 3}}}}
event: [N2 dies]
plan:
  - assign MAIN to S1
  - nobody takes DB#2
because:
  - N2 went down; S1 is the only node that can take it; the replica on N1 has a lower promotion score than another; the replica on S2 has a lower promotion score than another
  - 'no node can take it: N1 already has an instance of DB; N2 is down; S1 already has an instance of DB; S2 already has an instance of DB'
then: {MAIN: S1, DB#1: N1, DB#2: null, DB#3: S1, DB#4: S2}
