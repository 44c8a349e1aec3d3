"""Cloud providers of the address types, and the thread and the process that call them."""
