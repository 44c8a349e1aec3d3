"""The generator of the stored cases. It needs root and the git history, and is run by hand, once for each release::

    .venv/bin/python -m tests.stored_data.write 0.6.0

Add the release to ``releases.py`` first. Never write the cases of an earlier release again to make a test pass.
"""
