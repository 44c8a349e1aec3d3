"""Questions to other nodes and their jobs, which ``Resource`` and the API objects of packages share."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any, Final

from clussvc.admin.handlers.base import BadArgument, Handler, Refused
from clussvc.api.requests import Plain
from clussvc.model.messages import Message
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32

if TYPE_CHECKING:
    pass


JOB_TOPIC: Final = "job"
DISK_CHECK_TOPIC: Final = "mirror disk"


def ask_node(handler: Handler, node: str, question: Plain) -> Plain:
    """Return the reply to a node query. Raises Refused if there is none."""
    answer = handler.access.inquire(question, [node])[node]
    if "silent" in answer:
        template = "{node} did not answer: {problem}. Repeat the command when the node is up."
        message = Message(template, node=node, problem=answer["silent"])
        raise Refused(Report(code="node-unreachable", status=Win32.NODE_UNREACHABLE, message=message))
    return dict(answer)


def ask_job(handler: Handler, node: str, job_id: str, **more: Any) -> Plain:
    """Return the state of a job; see :func:`clussvc.service.queries.jobs.answer_job` for ``more``."""
    if not re.fullmatch(r"[0-9a-f]{8,64}", job_id):
        raise BadArgument("A job id consists of 8 to 64 hexadecimal digits.")
    word = handler.manifest.word if handler.manifest else ""
    question = {"topic": JOB_TOPIC, "id": job_id, "package": word, **more}
    return dict(ask_node(handler, handler.node(node).name, question)["state"])


def json_object(text: str) -> Plain:
    """Parse the arguments of a job. Raises Refused."""
    try:
        return dict(json.loads(text))
    except ValueError, TypeError:
        raise BadArgument("The arguments of a job must be a JSON object.") from None
