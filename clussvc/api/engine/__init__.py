"""Operations: changes of several steps that finish or roll back without their client (docs/decisions/operations.md)."""
