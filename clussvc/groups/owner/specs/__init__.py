"""The specifications that an owner sends to its resource monitors: their content, and when they are sent again."""
