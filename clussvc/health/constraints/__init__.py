"""Problems and reports about group dependencies and capacity."""
