# Runs a cocotb test under a seat of the type `sim`; see docs/guides/schedulers.md.
SIM ?= icarus
SIM_CMD_PREFIX = quartermaster seat run sim --wait 2h --

VERILOG_SOURCES = $(CURDIR)/adder.v
COCOTB_TOPLEVEL = adder
COCOTB_TEST_MODULES = test_adder

include $(shell cocotb-config --makefiles)/Makefile.sim
