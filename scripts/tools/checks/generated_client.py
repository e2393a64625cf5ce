"""Generates a client from a node's OpenAPI document with openapi-python-client, and uses it against that node."""

import importlib
import io
import os
import re
import sys
import tarfile
import typing
from pathlib import Path
from typing import Any

from testkit import ROOT
from testkit.checks import expect, expect_equal, say
from testkit.cluster import LARGE_LICENSE, Member, start_cluster
from testkit.process import run
from testkit.tool import run_main, temp_dir

PACKAGE = "quartermaster_api"


def generate(node: Member, work: Path) -> None:
    document = work / "openapi.json"
    document.write_text(node.request("GET", "openapi.json").text, encoding="utf-8")
    command = ["generate", "--meta", "none", "--path", document, "--config", ROOT / "examples/openapi-python-client.yaml"]
    env = {"PYTHONPATH": os.environ["PYTHONPATH"]}
    result = run(sys.executable, "-m", "openapi_python_client", *command, env=env, cwd=work, timeout=None)

    # Streams of usage reports are the only part of the API that the generator may leave out.
    output = result.stdout + result.stderr
    warnings = [line for line in output.splitlines() if re.match("WARNING|ERROR|Unable", line)]
    expect(all("POST /api/v1/usage " in line for line in warnings), f"the generator drops nothing:\n{output}")
    sys.path.insert(0, str(work))


class Api:
    """Calls the generated functions by name, because they do not exist until the test runs."""

    def __init__(self, node: Member) -> None:
        self.client = importlib.import_module(PACKAGE).AuthenticatedClient(
            node.api, token=node.cluster.token, verify_ssl=node.tls(), httpx_args={"trust_env": False}
        )
        self.models = importlib.import_module(f"{PACKAGE}.models")
        self.types = importlib.import_module(f"{PACKAGE}.types")

    def function(self, operation: str) -> Any:
        return importlib.import_module(f"{PACKAGE}.api.default.{operation}").sync_detailed

    def call(self, operation: str, *, status: int = 200, **arguments: object) -> Any:
        response = self.function(operation)(client=self.client, **arguments)
        expect_equal(response.status_code, status, f"status of {operation}, which returned {response.content[:300]}")
        return response.parsed


def check_licenses(api: Api) -> None:
    [license] = [one for one in api.call("list_licenses").items if one.label == "Solver"]
    expect(any(isinstance(term, api.models.SeatsTerm) and term.count == 1 for term in license.terms), "the term has a type")

    document = api.types.File(io.BytesIO(api.call("get_license_text", id=license.id)))
    api.call("remove_license", id=license.id, status=204)
    expect_equal(api.call("install_license", body=document, status=201).id, license.id, "the installed license")


def check_seats(api: Api) -> None:
    request = api.models.CheckoutRequest(type_="sim")
    seat = api.call("checkout", body=request, status=201).seat
    expect_equal(api.call("checkout", body=request, status=409).error.code, "no_seat_left", "the second checkout")

    # This client does not check types at run time, but others do.
    expect_equal(typing.get_type_hints(api.function("beat_session"))["id"], type(seat), "the type of a session's id")
    api.call("beat_session", id=seat, body=api.models.BeatRequest())
    api.call("return_session", id=seat, status=204)


def check_usage(api: Api) -> None:
    reports = [api.models.Report(slave=slave, sequence=1, rows=[api.models.Row(bytes_=5)]) for slave in "abc"]
    results = api.call("report_usage", body=api.models.Reports(reports)).results
    expect_equal([result.status for result in results], ["accepted"] * 3, "the results of a batch")
    expect_equal(api.call("report_usage", body=reports[0]).results[0].status, "duplicate", "the result of a retry")
    expect_equal([slave.slave for slave in api.call("list_slaves", name=["a", "c"]).items], ["a", "c"], "the named slaves")


def check_journal(api: Api) -> None:
    events = [event for record in api.call("list_journal", after=0).records for event in record.events]
    names = [event.name for event in events if isinstance(event, api.models.ClusterInitializedEvent)]
    expect_equal(names, ["test"], "the cluster's name in the journal")

    with tarfile.open(fileobj=api.call("true_up_report").payload) as archive:
        expect("report.html" in archive.getnames(), "the true-up report is an archive")


def check_reads(api: Api, document: dict[str, Any]) -> None:
    """Parses the response of every read that needs no parameter."""
    reads = [methods["get"] for path, methods in document["paths"].items() if "get" in methods and "{" not in path]
    for read in reads:
        operation = re.sub("[A-Z]", r"_\g<0>", read["operationId"]).lower()
        expect(api.call(operation) is not None, f"the response of {operation} is parsed")
    say(f"the generated client handles licenses, seats, usage, the journal and {len(reads)} other reads")


def main() -> None:
    with temp_dir() as work, start_cluster(work, 1, tls=True) as cluster:
        cluster.install_licenses(LARGE_LICENSE, {"label": "Solver", "seats": [{"type": "sim", "count": 1}]})
        node = cluster.members[0]
        generate(node, work)

        api = Api(node)
        check_licenses(api)
        check_seats(api)
        check_usage(api)
        check_journal(api)
        check_reads(api, node.request("GET", "openapi.json").json())


if __name__ == "__main__":
    run_main(main)
