"""The Generic Script type, which runs resource scripts written in Python."""
