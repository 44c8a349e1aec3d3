why: The cluster's preferred site does not draw all instances of a parallel group into one site.
given:
  nodes: {N1: up, N2: up, S1: up, S2: up}
  sites: {North: [N1, N2], South: [S1, S2]}
  preferred_site: South
  groups:
    WEB: {parallel: 3, at: [S1, null, null], resources: {APP: }}
plan:
  - assign WEB#2 to N1
  - assign WEB#3 to N2
because:
  - the instance was added; N1 is one of the nodes that can take it
  - the instance was added; N2 is one of the nodes that can take it
then: {WEB#1: S1, WEB#2: N1, WEB#3: N2}
