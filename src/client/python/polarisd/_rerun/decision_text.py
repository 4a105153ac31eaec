"""Words the decisions of the planner for a caller of `map`."""

from __future__ import annotations

from datetime import datetime

from ..errors import PolarisError
from .facts import Decision, Facts, PreviousJob, Repetition

AMEND_ADVICE = "If you change the code, pass amend=True to keep the answers so far"
AGAIN = "again=True to run all rows"
REMEDIES = {
    "delivery": "Pass that delivery to keep its answers",
    "fixed-fields": "Pass another run_name",
    "newer-answers": "Pass amend=True to keep the older answers",
}
"""Advice for the changes that need more than a mention of `amend`."""
OLD_ANSWERS_HOURS = 1
"""Younger answers are those of an ordinary restart."""


def answer_age(job: PreviousJob, now: float) -> str | None:
    """Returns None unless the job has old answers. @param now epoch seconds"""
    began = datetime.fromisoformat((job.json["startedAt"] or job.created_at).replace("Z", "+00:00")).timestamp()
    hours, minutes = divmod(int(now - began) // 60, 60)
    if job.done == 0 or hours < OLD_ANSWERS_HOURS:
        return None
    age = f"{hours}h {minutes}m" if hours < 24 else f"{hours // 24}d {hours % 24}h"
    return f"the replayed answers of job {job.id} are up to {age} old"


def repetition(repeated: Repetition) -> str:
    return f"job {repeated.job.id} {'may have' if repeated.job.uncertain > 0 else 'has'} done {repeated.rows:,} of the rows that would run"


def stored(job: PreviousJob) -> str:
    has_other_code = any(version != job.json["code"]["version"] for version in job.json.get("versions") or ())
    note = ", which may predate a change of the code" if has_other_code else ""
    return f"job {job.id} has run this code over these rows, so these are its answers{note}; again=True runs it anew"


def reused(job: PreviousJob) -> str:
    changes = " and ".join(change.text for change in job.changes)
    rest = "" if job.rerun_at is None else ". Those run again, and the rest have older answers"
    return f"the rows that job {job.id} has done keep their answers" + (changes and f", although {changes}") + rest


def is_unrelated(job: PreviousJob, facts: Facts) -> bool:
    """Whether nothing suggests that the call repeats rows of the job, as in a loop over several lists."""
    if not job.is_latest or facts.reuse or facts.own is not None or (job.state == "running" and job.failed > 0):
        return False
    return job.comparison is None or job.comparison.done == 0


def started_over(decision: Decision, facts: Facts) -> str:
    job, change = decision.job, decision.change
    assert job is not None, "a first run needs no reason"
    if decision.reason == "cancelled":
        why = f"job {job.id} is cancelled; amend=True would have kept its answers"
    elif job.is_latest and job.state == "running":
        why = f"the rows differ from those of job {job.id}, which is still running"
    elif job.is_aside and job.shared.done == job.done and not job.is_read_only:
        why = f"job {job.id} was set aside by a call with other rows; amend=True would have kept its answers"
    elif change is None or is_unrelated(job, facts):
        why = f"the rows differ from those of job {job.id}; reuse=True runs only new and changed rows"
    elif job in facts.other_fields:
        why = change.text or f"job {job.id} has other options"
    else:
        why = f"{change.text}; amend=True would have kept the answers of job {job.id}"
    return f"starting over, since {why}"


def other_call(job: PreviousJob) -> str:
    advice = "Its own call continues it. amend=True keeps answers across such a change only under a run_name"
    return f"starting over beside the unfinished job {job.id}, since {job.changes[-1].text}. {advice}"


def refusal(decision: Decision) -> PolarisError:
    job, change = decision.job, decision.change
    if job is not None and change is not None:
        status = "must not repeat its rows" if job.has_effects else "has done rows"
        why = f"job {job.id} {status}, and {change.text}"
        advice = f"{REMEDIES.get(change.kind, 'Pass amend=True to keep its answers')}, or {AGAIN}"
    elif job is not None and decision.reason == "running":
        why = f"job {job.id}, which may have done some of these rows, is still running"
        advice = f"Wait for its end, or stop it with: polaris job pause {job.id}. Or pass {AGAIN}"
    elif decision.repeated is not None and decision.reason == "unfinished":
        why = f"the unfinished at-most-once {repetition(decision.repeated)}"
        advice = f"Leave them out, or pass {AGAIN}" if decision.repeated.job.is_read_only else f"Pass reuse=True to run only the others, or {AGAIN}"
    elif decision.repeated is not None:
        why, advice = repetition(decision.repeated), "Leave them out, or pass amend=True to run them again"
    elif decision.reason == "removed":
        why, advice = "this call has run before, and its last job was deleted", f"Pass {AGAIN}"
    else:
        why, advice = f"the answers of the previous job cannot be kept ({decision.reason})", f"Pass {AGAIN}"
    return PolarisError("WRONG_STATE", f"{why}; nothing ran. {advice}")
