"""The planner decides what a call does that may have run before. It is a pure function of the facts, and the first rule that applies wins.

This is the port of src/client/rerun/planner.ts, which gives the reason for each rule. It has only the rules that a `map` can meet: its
answers can always be reused, and of its jobs over other rows, all but the latest are running or set aside.
Both pass test/client/rerun/cases.ts.
"""

from __future__ import annotations

from typing import Sequence

from .facts import Change, Decision, Facts, PreviousJob, Repetition


def plan(facts: Facts) -> Decision:
    if facts.again and not is_joined(facts):
        return Decision("start-over", "again")
    if facts.is_named:
        return plan_named(facts)
    if facts.is_latest_removed:
        return Decision("refuse", "removed")
    is_superseded = any(is_wanted(facts, job) for job in facts.other_rows)
    if facts.own is not None and not is_superseded:
        return plan_same_rows(facts, facts.own)
    return plan_other_fields(facts) or plan_other_rows(facts)


def is_joined(facts: Facts) -> bool:
    own = facts.own
    states = ("running", "paused") if facts.front_end == "client" else ("running",)
    return not facts.is_named and own is not None and not own.is_ending and not own.changes and own.state in states


def wants_rows(facts: Facts) -> bool:
    return facts.reuse or (facts.own is not None and facts.own.is_handed_over)


def plan_named(facts: Facts) -> Decision:
    job = facts.own or next(iter(facts.other_rows), None)
    if job is None:
        return Decision("start-over", "first-run")
    if job.state == "deleted":
        return Decision("refuse", "deleted", job)
    if (conflict := conflict_of(facts, job)) is not None:
        return conflict
    if job is facts.own and not job.changes and job.state != "cancelled":
        return plan_same_rows(facts, job)
    if job.state == "running":
        return Decision("refuse", "running", job)
    return Decision("reuse", "named", job)


def plan_same_rows(facts: Facts, job: PreviousJob) -> Decision:
    if job.state != "cancelled":
        return conflict_of(facts, job) or Decision("continue" if has_work_left(job) else "print", "same-rows", job)
    if facts.amend or facts.reuse:
        return plan_reuse(facts, job)
    return Decision("start-over", "cancelled", job)


def plan_other_fields(facts: Facts) -> Decision | None:
    """Refuses the call if a job in `other_fields` blocks it. An unfinished job there has another delivery, so the call cannot continue it."""
    blocking = next((job for job in facts.other_fields if is_unfinished(job) and (facts.amend or job.has_effects)), None)
    return None if blocking is None else Decision("refuse", "changed", blocking, first_change_of(blocking))


def plan_other_rows(facts: Facts) -> Decision:
    jobs = [job for job in facts.other_rows if may_matter(facts, job)]
    if len(jobs) == 1 and is_wanted(facts, jobs[0]) and not jobs[0].has_effects and not facts.amend:
        return plan_reuse(facts, jobs[0])
    if uncompared := [job for job in jobs if not job.is_compared]:
        return Decision("compare", jobs=uncompared)
    compared = [job for job in jobs if job.comparison is not None]
    for job in compared:
        if job.state == "running" and (wants_rows(facts) or job.shared.is_repair) and touched_rows(job) > 0:
            return Decision("refuse", "running", job)
    return plan_compared(facts, [job for job in compared if job.state != "running"])


def plan_compared(facts: Facts, compared: Sequence[PreviousJob]) -> Decision:
    jobs = [job for job in compared if not job.is_aside or is_resumed(facts, job, compared)]
    sources = [job for job in jobs if not job.is_read_only]
    repaired = None if wants_rows(facts) else next((job for job in sources if job.shared.is_repair and not is_outdated(facts, job)), None)
    job = repaired or best_source(facts, sources)
    guarded = next((one for one in jobs if (job is None or one.is_read_only) and must_not_repeat(one, compared)), None)
    if guarded is not None and (guarded.is_read_only or not wants_rows(facts)):
        return Decision("refuse", "unfinished", guarded, repeated=Repetition(guarded, shared_rows(guarded)))
    if job is None and not (wants_rows(facts) and facts.other_rows):
        return plan_all_rows(facts, compared)
    effects = most_repeated(job, [one for one in jobs if one.has_effects])
    if effects is not None and not facts.amend:
        return Decision("refuse", "repeats-effects", effects.job, repeated=effects)
    if job is None:
        return Decision("start-over", "no-shared-rows")
    if facts.own is not None and job.is_latest and job.id == facts.own.id and job.state == "paused":
        return plan_same_rows(facts, facts.own)
    if is_spot_check_of(job):
        return conflict_of(facts, job) or Decision("start-over", "other-rows", job)
    repeated = effects or most_repeated(job, [one for one in compared if one.is_aside or job.is_aside])
    return conflict_of(facts, job) or Decision("reuse", "repair" if job is repaired else "requested", job, repeated=repeated)


def is_resumed(facts: Facts, job: PreviousJob, compared: Sequence[PreviousJob]) -> bool:
    if not shares_rows(job) or is_outdated(facts, job):
        return False
    if not is_unfinished(job):
        return not job.is_read_only
    is_asked = wants_rows(facts) or facts.amend or job.has_effects
    return is_asked and job.shared.done >= job.done and not is_overtaken(job, compared)


def must_not_repeat(job: PreviousJob, compared: Sequence[PreviousJob]) -> bool:
    if not job.has_effects or not is_unfinished(job) or shared_rows(job) == 0:
        return False
    if not job.is_read_only and job.shared.begun >= job.failed + job.uncertain:
        return False
    return job.shared.done >= job.done and not is_overtaken(job, compared)


def is_overtaken(job: PreviousJob, compared: Sequence[PreviousJob]) -> bool:
    ended = [other for other in compared if other.created_at > job.created_at and other.state != "paused"]
    return any(later.shared.done > 0 and done_only_by(job, later) < shared_rows(job) / 2 for later in ended)


def is_spot_check_of(job: PreviousJob) -> bool:
    return job.has_effects and is_unfinished(job) and shared_rows(job) == 0 and job.shared.rows <= job.done


def is_outdated(facts: Facts, job: PreviousJob) -> bool:
    conflict = conflict_of(facts, job)
    return conflict is not None and conflict.action == "start-over"


def best_source(facts: Facts, jobs: Sequence[PreviousJob]) -> PreviousJob | None:
    offered = [job for job in jobs if wants_rows(facts) or (facts.amend and is_unfinished(job))]
    usable = [job for job in offered if is_wanted(facts, job) or job.shared.is_repair or shares_rows(job)]
    return max(usable, key=lambda job: job.shared.done, default=None)


def most_repeated(reused: PreviousJob | None, jobs: Sequence[PreviousJob]) -> Repetition | None:
    def rows_of(job: PreviousJob) -> int:
        if reused is None:
            return shared_rows(job)
        uncertain = max(0, uncertain_rows(job) - (uncertain_rows(reused) if reused.is_handed_over else 0))
        left = job.shared.begun - shared_points(job.shared.begun_ranges, reused.shared.done_ranges or ())
        rerun = shared_points(job.shared.done_ranges or (), reused.rerun_at or ())
        return done_only_by(job, reused) + rerun + (min(uncertain, left) if job.created_at > reused.created_at else 0)

    repetitions = [Repetition(job, rows) for job in jobs if job is not reused and (rows := rows_of(job)) > 0]
    return max(repetitions, key=lambda repetition: repetition.rows, default=None)


def plan_reuse(facts: Facts, job: PreviousJob) -> Decision:
    return conflict_of(facts, job) or Decision("reuse", "requested", job)


def plan_all_rows(facts: Facts, compared: Sequence[PreviousJob]) -> Decision:
    if facts.other_fields:
        similar = facts.other_fields[0]
        return Decision("start-over", "changed", similar, first_change_of(similar))
    repeated = most_repeated(None, compared)
    job = repeated.job if repeated else next((one for one in facts.other_rows if one.is_latest), None)
    if job is None:
        return Decision("start-over", "first-run")
    if (conflict := conflict_of(facts, job)) is not None:
        return conflict._replace(action="start-over")
    return Decision("start-over", "other-rows", job)


def conflict_of(facts: Facts, job: PreviousJob) -> Decision | None:
    for change in job.changes:
        action = effect_under_name(facts, job, change.kind) if facts.is_named else effect_of(facts, job, change.kind)
        if action != "keep":
            return Decision(action, "changed", job, change)
    return None


def effect_under_name(facts: Facts, job: PreviousJob, kind: str) -> str:
    if facts.amend and kind not in ("delivery", "fixed-fields"):
        return "keep"
    is_unbegun = job.state != "running" and job.done == 0 and job.absent_rows == 0 and not job.has_effects
    return "start-over" if is_unbegun else "refuse"


def effect_of(facts: Facts, job: PreviousJob, kind: str) -> str:
    if kind == "delivery":
        return "refuse" if has_work_left(job) else "keep"
    if facts.amend:
        return "keep"
    if kind in ("code", "opened-files"):
        return "start-over" if may_restart(facts, job) else "refuse"
    if kind == "mixed-versions":
        return "start-over" if facts.reuse and not is_unfinished(job) and not job.has_effects else "keep"
    if kind == "newer-answers":
        return "refuse" if job.rerun_at is None else "keep"
    assert kind == "objects", kind
    return "refuse"


def may_restart(facts: Facts, job: PreviousJob) -> bool:
    if not job.has_effects or touched_rows(job) == 0:
        return True
    return facts.front_end == "client" and not is_unfinished(job) and not wants_rows(facts)


def may_matter(facts: Facts, job: PreviousJob) -> bool:
    if job.state == "running":
        return job.has_effects
    return is_unfinished(job) or is_wanted(facts, job) or any(other.is_aside for other in facts.other_rows)


def is_wanted(facts: Facts, job: PreviousJob) -> bool:
    return job.is_latest and wants_rows(facts)


def is_unfinished(job: PreviousJob) -> bool:
    return job.is_handed_over if job.state == "cancelled" else job.state != "done" or job.uncertain > 0


def has_work_left(job: PreviousJob) -> bool:
    return job.state in ("running", "paused") or (job.failed > 0 and job.state != "cancelled")


def touched_rows(job: PreviousJob) -> int:
    return (job.comparison or job).done + job.uncertain


def shares_rows(job: PreviousJob) -> bool:
    return job.shared.done > 0 or (job.shared.begun > 0 and job.has_effects)


def shared_rows(job: PreviousJob) -> int:
    return job.shared.done + uncertain_rows(job)


def uncertain_rows(job: PreviousJob) -> int:
    return min(job.uncertain, job.shared.begun)


def done_only_by(job: PreviousJob, other: PreviousJob) -> int:
    if job.shared.done_ranges is None or other.shared.done_ranges is None:
        return max(0, job.shared.done - other.shared.done)
    return job.shared.done - shared_points(job.shared.done_ranges, other.shared.done_ranges)


def common_ranges(left: Sequence[Sequence[int]], right: Sequence[Sequence[int]]) -> list[tuple[int, int]]:
    common, reached = [], 0
    for start, end in sorted(map(tuple, (*left, *right))):
        if start < min(end, reached):
            common.append((start, min(end, reached)))
        reached = max(reached, end)
    return common


def shared_points(left: Sequence[Sequence[int]], right: Sequence[Sequence[int]]) -> int:
    return sum(end - start for start, end in common_ranges(left, right))


def first_change_of(job: PreviousJob) -> Change:
    return job.changes[0] if job.changes else Change("fields")
