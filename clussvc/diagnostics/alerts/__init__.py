"""Alerts: which problems and events are sent, how they form incidents, and which node sends them.

See docs/decisions/alerts.md. :mod:`clussvc.service.workers.alerts` runs this in the service.
"""
