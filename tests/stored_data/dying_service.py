"""Runs ``clussvc``, and kills it just before its Nth change of the data directory: ``dying_service.py N WORDS``.

Only the changes of the conversion count. The service starts normally if that needs fewer.
"""

import os
import signal
import sys

from clussvc.service.main import main

CHANGES = ("os.rename", "os.remove", "os.mkdir", "os.rmdir", "sqlite3.connect")
left = int(sys.argv[1])


def count(event, arguments):
    global left
    if event not in CHANGES or "-copy" in str(arguments[0]):
        return
    frame = sys._getframe()
    while frame is not None and not frame.f_code.co_filename.endswith(("installation.py", "_conversion.py")):
        frame = frame.f_back
    if frame is not None:
        left -= 1
        if not left:
            os.kill(os.getpid(), signal.SIGKILL)


sys.addaudithook(count)
sys.exit(main(sys.argv[2:]))
