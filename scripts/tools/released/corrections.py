"""Updates the recorded responses that later builds have deliberately corrected or extended."""

import json
import re
from typing import Any, NamedTuple

from released import early_renewals, exceptions, silence
from released.compare import VARIES
from released.questions import Question
from released.versions import Version

NO_LOSS = ("license This year (", "license Ends on the third day (", "License Splunk Enterprise Download Trial (")
"""The licenses whose expiry reduces nothing, because another license has taken over or their group is not active."""
VAGUE = ": what it gave counts no more"
"""The former ending of the messages that now say which amount has dropped."""

SKIPPED_DAYS = 6
"""The days of the recorded statements on which the cluster never ran, according to their own notes."""

FIRST_STACK = "renewed"
"""The only stack that the fixtures had before 26 March."""


class EarlyDays(NamedTuple):
    """The effect of leaving out the days before 26 March from a fixture's renewal view."""

    idle: int
    """The number of those days that were counted as idle."""
    percentiles: dict[str, int]
    """The percentiles of the stack `enterprise` that change."""


EARLY_DAYS = {
    (0, 4): EarlyDays(6, {"p50": 66_102_441, "p90": 67_135_921}),
    (0, 5): EarlyDays(4, {"p50": 66_102_441}),
    (0, 6): EarlyDays(4, {"p50": 66_106_442}),
}
CSV_COLUMNS = {"p50": 14, "p90": 15, "idle_days": 20}

SILENT_SLAVES: dict[Version, tuple[str | None, ...]] = {
    (0, 4): ("6A4D2A0C-0000-4000-8000-000000000002", "6A4D2A0C-0000-4000-8000-0000000000AA", "brief"),
    (0, 5): ("silent", "6A4D2A0C-0000-4000-8000-000000000002", "6A4D2A0C-0000-4000-8000-0000000000AA", None),
    (0, 6): ("away", "silent", "6A4D2A0C-0000-4000-8000-0000000000AA", None),
}
"""The slaves and agents of each fixture that had been silent for days when it was recorded. `None` summarizes the rest."""

UNTRUSTED_LICENSES = {
    (0, 4): ["b8e02107e01ab05c64f89370676af6b84402ad2055ec1236bf42e2d6665de617"],
    (0, 5): ["4c75536fd8b915db379a8fdd16c0c35fb81c09580e6d59df16e2e3d49000acaa"],
    (0, 6): ["d9e55523238589fc2073e755ff8f31a1b0800cfae20ddbf199b6166a75b46590"],
    (0, 7): ["48dfdf9650f70a853378222e0af4fe5a5551b7624465c3c11ad49d317fec2890"],
    (0, 8): [
        "88c8c65b4219a946b6046cc85c606f86640dc292ea792f0a63b738b6f011bae9",
        "cf3d554f315b3e509f844bd17452d718a4882483a22d66b3fe7341d1e59985a5",
    ],
}
"""The licenses that each release lists as `untrusted`."""

MISSING_DATA = re.compile(r" ?Data of slaves? [^.]+ may be missing, because reports have stopped\.")

REWORDED_ERRORS = {
    r"There is no stack (\w+): see": r"Stack \1 not found. Install a license for it first, or see",
    r"\(the right (\w+)\)": r"(requires the `\1` right)",
    r"this needs the right (\w+)": r"this request requires the `\1` right",
    r"this needs a credential: Basic, or a token as Bearer": "authentication is required; use Basic, or a Bearer token",
    r"user and password, or the token, are not good": "invalid credentials",
    r"failed logins of this user": "failed logins for this user",
    r"the document cannot be read: it begins like no license format that is known here; give": (
        "cannot read the license: unknown license format; provide"
    ),
    r"not JSON: EOF": "invalid JSON: EOF",
    r"expected a field, and the object is empty": "expected a field, found an empty object",
    r"a string is needed": "expected a string",
    r"is (\d+) to (\d+), not (\d+); choose a number within these bounds": (
        r"must be between \1 and \2, not \3; choose a value in that range"
    ),
}
"""Our own sentences in the vendors' error formats. All other text in those formats must stay as it was recorded."""


def corrected(recorded: Question, release: Version) -> Question:
    """Returns a recorded request with the response that is expected today."""
    if release in exceptions.PEAK_DEMAND:
        correct_demand(recorded)
    if release in exceptions.SIGNING_ADVICE:
        add_signing_advice(recorded)
    if release in exceptions.LICENSE_NAMES:
        add_products(recorded)
    if release in exceptions.UNREPORTED_LEVELS:
        correct_unreported_level(recorded)
    if release in exceptions.SKIPPED_DAYS:
        correct_accounting(recorded)
    if release in exceptions.ATTENTION_ITEMS:
        correct_attention(recorded, release)
    if release in exceptions.EARLY_DAYS:
        correct_idle_days(recorded, release)
    if release in exceptions.SILENCE_AS_LOSS:
        silence.correct(recorded)
    if release in exceptions.ACCOUNT_WORDING:
        reword_accounts(recorded)
    if release in exceptions.UNTRUSTED_LICENSES:
        add_untrusted_licenses(recorded, release)
    if release in exceptions.POOL_WARNINGS:
        correct_pool_warnings(recorded, release)
    if release in exceptions.PROVISIONAL_NOTE:
        reword_provisional_note(recorded)
    if release in exceptions.SILENT_POOL:
        add_silent_pool(recorded, release)
    if release in exceptions.EARLY_RENEWALS:
        early_renewals.correct(recorded)
    if release in exceptions.OLD_AGENTS:
        add_old_agents(recorded)
    if release in exceptions.UNKNOWN_REVISION:
        mask_unknown_revision(recorded)
    if release in exceptions.REWORDED_VENDOR_ERRORS:
        reword_errors(recorded)
    if release in exceptions.SOURCE_LICENSES:
        recorded = with_corrected_sources(recorded)
    if release in exceptions.EXPIRY_MESSAGES:
        recorded = with_corrected_messages(recorded)
    return recorded


def correct_surface(promised: dict[str, Any], release: Version) -> None:
    """Removes what a release's recorded surface no longer promises."""
    if release in exceptions.RENEWED_LICENSE_METRIC:
        correct_metrics(promised["metrics"])


def mask_unknown_revision(recorded: Question) -> None:
    """Masks the revision of a release that was built without one, because a package reports one."""
    text = json.dumps(recorded["answer"])
    recorded["answer"] = json.loads(re.sub(r'("(?:build_)?hash": )"unknown"', rf'\1"{VARIES}"', text))


def reword_errors(recorded: Question) -> None:
    if recorded["status"] >= 400:
        text = json.dumps(recorded["answer"])
        for old, new in REWORDED_ERRORS.items():
            text = re.sub(old, new, text)
        recorded["answer"] = json.loads(text)


def with_corrected_sources(recorded: Question) -> Question:
    if recorded["path"] in ("/api/v1/sources", "/api/v1/sources/splunk-1"):
        # The license "This year" was renewed early, so its expiry lowered no limit.
        old, new = '"next_expiry": "2026-03-18T22:59:59.000Z"', '"next_expiry": "2026-03-20T11:00:00.000Z"'
        return {**recorded, "answer": json.loads(json.dumps(recorded["answer"]).replace(old, new))}
    if recorded["path"] == "/api/v1/source-licenses" and recorded["status"] == 200:
        return {**recorded, "answer": unshared(recorded["answer"])}
    return recorded


def with_corrected_messages(recorded: Question) -> Question:
    if not re.search("/(messages|forecast)", recorded["path"]):
        return recorded
    response = recorded["answer"]
    if isinstance(response, list):
        response = corrected_feed(response)
    elif "entry" in response:
        entries = without_harmless_expiries(response["entry"])
        response = {**response, "entry": entries, "paging": {**response["paging"], "total": len(entries)}}
    elif "items" in response:
        response = {**response, "items": without_harmless_expiries(response["items"])}
    elif not without_harmless_expiries([response]):
        return {**recorded, "status": 404, "answer": {}}
    return {**recorded, "answer": mask_reworded_messages(response)}


def add_signing_advice(recorded: Question) -> None:
    """Adds the command that signs a request body to our own hint in the vendors' error formats."""
    formats = {"/v1/license": "redis", "/admin/license": "immuta"}
    if recorded["path"] not in formats:
        return

    hint = "`quartermaster license sign` wrote it"
    command = f"quartermaster license sign --format {formats[recorded['path']]} --key KEY --claims FILE --request-body"
    advice = f"to sign a request body yourself, run `{command}`"
    recorded["answer"] = json.loads(json.dumps(recorded["answer"]).replace(hint, f"{hint}; {advice}"))


def add_products(recorded: Question) -> None:
    """Adds the product to the sentences that name a vendor's license."""
    text = json.dumps(recorded["answer"])
    for old, new in (
        ('"Example Corp production: quota', '"Splunk Example Corp production: quota'),
        ('"License Corp Example Ltd (', '"License Redis Enterprise for Corp Example Ltd ('),
        ('"License elastic-last (', '"License Elasticsearch platinum ('),
    ):
        text = text.replace(old, new)
    recorded["answer"] = json.loads(text)


def correct_unreported_level(recorded: Question) -> None:
    """Makes the use of flash shards unknown instead of 0, because the fixtures' slaves report only RAM shards."""
    if not recorded["path"].startswith("/api/v1/renewals?") or not isinstance(recorded["answer"], dict):
        return

    for expiring in recorded["answer"].get("licenses", []):
        for loss in expiring["losses"]:
            if (loss["kind"], loss["name"]) == ("level", "flash_shards"):
                loss["current"] = None


def correct_metrics(metrics: dict[str, Any]) -> None:
    """Removes the expiry of "This year", which was renewed early and must not raise an alert."""
    labels = metrics.get("quartermaster_source_license_expiry_timestamp_seconds", {}).get("labels", {})
    if "This year" in labels.get("label", []):
        labels["label"].remove("This year")


def correct_accounting(recorded: Question) -> None:
    """Corrects the views that took the days on which a fixture's cluster never ran for idle ones."""
    view = recorded["answer"]
    if recorded["status"] != 200:
        return

    if recorded["path"].startswith("/api/v1/usage/top?"):
        for row in view["rows"]:
            row.update(average_bytes=VARIES, before_bytes=None)
    elif recorded["path"] == "/api/v1/attention":
        # Usage above a quota is now rounded up.
        for item in view["items"]:
            item["text"] = item["text"].replace("20.1 KB of", "20.2 KB of").replace("60 MB of", "60.1 MB of")
    elif recorded["path"].startswith(("/api/v1/statement?", "/api/v1/renewals?")):
        if isinstance(view, list):
            recorded["answer"] = [corrected_row(row) for row in view]
        else:
            correct_period(view)


def correct_demand(recorded: Question) -> None:
    """Corrects the peak demand of version 0.5, which added unused quotas to the 67,135,721 bytes of the busiest day."""
    old = "152.1 MB, including the unused quota of fixed-size pools"
    if recorded["path"].startswith("/api/v1/renewals?"):
        recorded["answer"] = json.loads(json.dumps(recorded["answer"]).replace(old, "64.1 MB"))


def reword_accounts(recorded: Question) -> None:
    """Says whose accounts a license limits."""
    text = json.dumps(recorded["answer"]).replace('"20 of 50 accounts"', '"20 of 50 accounts of this cluster"')
    old = "16 accounts need a seat, but the licenses allow only 1"
    new = "this would exceed the licensed accounts of this cluster: 16 in use, 1 allowed"
    recorded["answer"] = json.loads(text.replace(old, new))


def reword_provisional_note(recorded: Question) -> None:
    """Removes the term "late usage" from the note about days that are not final, because it applies only to final days."""
    text = json.dumps(recorded["answer"])
    recorded["answer"] = json.loads(text.replace("Late usage reports can still add", "Reports can still add"))


def add_untrusted_licenses(recorded: Question, release: Version) -> None:
    """Adds the items about licenses with a distrusted key, which are the first of the warnings that can wait."""
    if recorded["path"] != "/api/v1/attention" or recorded["status"] != 200:
        return

    items = recorded["answer"]["items"]
    place = 0 if release in exceptions.ATTENTION_ORDER else [item["kind"] for item in items].index("host_name_mismatch")
    items[place:place] = [{"kind": "license_untrusted", "name": name} for name in UNTRUSTED_LICENSES[release]]


def correct_pool_warnings(recorded: Question, release: Version) -> None:
    """Adds the end of the violations, and turns the item about the pool with a single warning into a note."""
    if not recorded["path"].startswith("/api/v1/attention") or recorded["status"] != 200:
        return

    items = recorded["answer"]["items"]
    for item in list(items):
        if item["kind"] == "pool_violated_slave_count":
            # The first of the five warnings is from 26 March, and counts for the following 30 days.
            ending = "; without further warnings, the violation ends when 2026-04-26 begins"
            item["next_step"] = item["next_step"].replace(" until enough warnings have expired", ending)
        elif item["kind"] == "pool_warning_count" and "have 5 warnings" not in item["text"]:
            items.remove(item)
            place = 0 if release in exceptions.ATTENTION_ORDER else [other["kind"] for other in items].index("slave_silent")
            items.insert(place, item | {"severity": "INFO"})


def add_silent_pool(recorded: Question, release: Version) -> None:
    """Adds the warning about the pool whose only slave had been silent for nine days."""
    if recorded["path"] != "/api/v1/attention" or recorded["status"] != 200:
        return

    items = recorded["answer"]["items"]
    place = 0 if release in exceptions.ATTENTION_ORDER else [item["kind"] for item in items].index("missing_data")
    items.insert(place, {"severity": "WARN", "kind": "all_slaves_silent", "name": f"auto_generated_pool_{FIRST_STACK}"})


def add_old_agents(recorded: Question) -> None:
    """Adds the item about the agent of version 0.4 that reported for the teams of that release's fixture."""
    if recorded["path"] == "/api/v1/attention" and recorded["status"] == 200:
        recorded["answer"]["items"].append({"kind": "old_agents"})


def correct_attention(recorded: Question, release: Version) -> None:
    """Updates the amounts in items and the summary that did not count its seat types, and adds the silent slaves."""
    if recorded["path"] != "/api/v1/attention" or recorded["status"] != 200:
        return

    items = recorded["answer"]["items"]
    omitted = 1
    if release == (0, 6):
        # The bound type `burst`, which has a queue, now takes one of the three places of its kind.
        items[:] = [item for item in items if (item["kind"], item["name"]) != ("no_seat_free", "workstation")]
        omitted = 2

    for item in items:
        item["text"] = (
            item["text"].replace("1.96 KB of 1000 B", "2000 B of 1000 B").replace("late usage has", "late usage of 720 B has")
        )
        if item["kind"] == "no_seat_free" and item["name"] is None:
            item.update(text=f"more seat types: {omitted}", command="quartermaster seat list")

    items += [{"kind": "missing_data", "name": slave} for slave in SILENT_SLAVES[release]]


def without_missing_data(response: Any) -> Any:
    """Removes the sentences that name slaves with missing data, which no release up to 0.6 wrote."""
    if isinstance(response, dict):
        return {key: without_missing_data(value) for key, value in response.items()}
    if isinstance(response, list):
        return [without_missing_data(item) for item in response if not (isinstance(item, str) and MISSING_DATA.fullmatch(item))]
    return MISSING_DATA.sub("", response) if isinstance(response, str) else response


def correct_idle_days(recorded: Question, release: Version) -> None:
    """Leaves out the days before a stack existed, which were counted as idle and observed."""
    if not recorded["path"].startswith("/api/v1/renewals?") or recorded["status"] != 200:
        return

    early = EARLY_DAYS[release]
    if isinstance(recorded["answer"], list):
        recorded["answer"] = [without_early_days(row, early) for row in recorded["answer"]]
        return

    for stack in recorded["answer"]["stacks"]:
        if stack["stack"] == FIRST_STACK:
            continue
        stack["idle_days"] -= early.idle
        if stack["stack"] == "enterprise":
            stack["percentiles"].update(early.percentiles)
        if verdict := stack.get("verdict"):
            verdict["observed_days"] -= early.idle
            verdict["reason"] = subtract(r"(?<=covers only )\d+", early.idle, verdict["reason"])


def without_early_days(row: str, early: EarlyDays) -> str:
    if ',"stack",' not in row or f'"{FIRST_STACK}"' in row:
        return row

    cells = row.split(",")
    cells[CSV_COLUMNS["idle_days"]] = str(int(cells[CSV_COLUMNS["idle_days"]]) - early.idle)
    if '"enterprise"' in row:
        for name, value in early.percentiles.items():
            cells[CSV_COLUMNS[name]] = str(value)
    # The observed days are in the reason, and in the column after it.
    return subtract(r'(?<=covers only )\d+|(?<=\.",)\d+(?=,$)', early.idle, ",".join(cells))


def subtract(pattern: str, amount: int, text: str) -> str:
    return re.sub(pattern, lambda number: str(int(number[0]) - amount), text)


def correct_period(view: dict[str, Any]) -> None:
    view["notes"] = VARIES
    if coverage := view["volume_coverage"]:
        coverage.update(days=coverage["days"] - SKIPPED_DAYS, complete=False)
    if "licenses" not in view:
        return

    for stack in view["stacks"]:
        stack["idle_days"] -= SKIPPED_DAYS
    # A type with denials is no longer said to cover its demand, and bound types are included.
    for demand in view["seat_types"]:
        if demand["true_denials"]:
            demand["text"] = VARIES
    view["seat_types"] += [{"type": name, "never_used": None} for name in ("cad", "sim")]
    view["seat_types"].sort(key=lambda demand: demand["type"])


def corrected_row(row: str) -> str:
    if ',"stack",' in row:
        row = re.sub(r"\d+(?=,{7}$)", lambda idle: str(int(idle[0]) - SKIPPED_DAYS), row)
    return re.sub(r',true,(?="pool"|"stack")', ",false,", row)


def unshared(page: Any) -> Any:
    """Lists a Splunk license once for each of its sources, because license managers do not share a quota."""
    items = []
    for item in page["items"]:
        items += [{**item, "sources": [name]} for name in item["sources"]] if item["unit"] == "bytes" else [item]
    return {**page, "items": items, "total": len(items)}


def without_harmless_expiries(items: list[Any]) -> list[Any]:
    return [item for item in items if not any(words in str(item) for words in NO_LOSS)]


def corrected_feed(lines: list[str]) -> list[str]:
    """Removes the messages about harmless expiries from an Atom feed, and corrects its total."""
    text = "".join(without_harmless_expiries(re.split(r"(  <entry>.*?</entry>\n)", "\n".join(lines), flags=re.DOTALL)))
    return re.sub(r"(?<=<opensearch:totalResults>)\d+", str(text.count("<entry>")), text).splitlines()


def mask_reworded_messages(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: mask_reworded_messages(item) for key, item in value.items()}
    if isinstance(value, list):
        return [mask_reworded_messages(item) for item in value]
    return VARIES if isinstance(value, str) and VAGUE in value else value
