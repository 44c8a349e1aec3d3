"""Names of virtual servers at DNS servers. Import it when a name is published: the library takes its time."""
