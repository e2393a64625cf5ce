# Compiles RocksDB into one static library, as the librocksdb-sys crate would, in a third of the time: twelve source
# files form one unit, so that their common headers are parsed only once.
#
#   make -f scripts/rocksdb.mk CRATE=… LZ4=… OUT=… [OPTIMIZE=-O2]
#
# CRATE is the unpacked source of librocksdb-sys, LZ4 the directory of lz4.h, and OUT the directory for librocksdb.a.
# An interrupted build resumes where it stopped. The flags come from the crate's build.rs; compare them after an update.
# This file is part of the cache key, so any edit makes every machine compile RocksDB again.

OPTIMIZE := -O2
PER_UNIT := 12
SOURCES := $(filter-out util/build_version.cc,$(shell cat $(CRATE)/rocksdb_lib_sources.txt))
# Do not add -msse4.2 or -mpclmul. RocksDB does not detect them at run time, and common virtual CPUs lack them.
FLAGS := -std=c++20 $(OPTIMIZE) -fPIC -ffunction-sections -fdata-sections -w -include cstdint \
  -DLZ4=1 -DNDEBUG=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX \
  -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT \
  -I$(CRATE)/rocksdb/include -I$(CRATE)/rocksdb -I$(CRATE) -I$(LZ4)

COUNT := $(shell echo $$(( ($(words $(SOURCES)) + $(PER_UNIT) - 1) / $(PER_UNIT) )))
UNITS := $(shell seq $(COUNT))
OBJECTS := $(UNITS:%=$(OUT)/unit-%.o) $(OUT)/build_version.o
# rustc passes the crate lz4-sys to the linker before this library, and GNU ld does not search backwards.
OBJECTS += $(OUT)/lz4.o $(OUT)/lz4hc.o

$(OUT)/librocksdb.a: $(OBJECTS)
	@rm -f $@.new
	@ar crs $@.new $^
	@mv $@.new $@
	@rm -f $^

# Each object is renamed once it is complete, so that make never mistakes a partial file for a finished one.
$(OUT)/unit-%.o:
	@printf '$(foreach file,$(wordlist $(shell echo $$(( ($* - 1) * $(PER_UNIT) + 1 ))),$(shell echo $$(( $* * $(PER_UNIT) ))),$(SOURCES)),#include "$(file)"\n)' \
	  | $(CXX) $(FLAGS) -x c++ -c - -o $@.new
	@mv $@.new $@
	@printf '    RocksDB: %d of %d\n' $$(ls $(OUT)/unit-*.o | wc -l) $(COUNT) >&2

$(OUT)/build_version.o: $(CRATE)/build_version.cc
	@$(CXX) $(FLAGS) -c $< -o $@.new
	@mv $@.new $@

# The crate lz4-sys always uses -O3.
$(OUT)/lz4.o $(OUT)/lz4hc.o: $(OUT)/%.o: $(LZ4)/%.c
	@$(CC) -O3 -fPIC -ffunction-sections -fdata-sections -w -c $< -o $@.new
	@mv $@.new $@
