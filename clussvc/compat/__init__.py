"""What others froze: the sentences, stored facts and rules of earlier releases, and the error numbers of Windows."""
