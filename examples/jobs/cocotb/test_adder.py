"""An ordinary cocotb test. It only reads the seat's number to show that the simulator has one."""

import os
from typing import Any

import cocotb
from cocotb.triggers import Timer


@cocotb.test()  # type: ignore[untyped-decorator]
async def adds_with_carry(dut: Any) -> None:
    cocotb.log.info("running under seat %s", os.environ.get("QUARTERMASTER_SEAT"))

    dut.a.value = 9
    dut.b.value = 8
    await Timer(1, "ns")
    assert dut.sum.value == 17
