"""Creating, joining and leaving a cluster; the node file; the choice of quorum; forced starts."""
