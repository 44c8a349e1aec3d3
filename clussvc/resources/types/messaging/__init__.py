"""The Message Queuing (RabbitMQ) and Message Trigger types."""
