"""Tables, colours and overviews, which commands build their output from."""
