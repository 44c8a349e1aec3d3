"""What earlier releases froze: their sentences, the facts inside stored sentences, and the rules of old levels."""
