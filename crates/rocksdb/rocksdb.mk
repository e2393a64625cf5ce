# Compiles RocksDB into one static library, as the librocksdb-sys crate would, but in a fraction of the time: twelve source
# files form one unit, so that their common headers are parsed only once.
#
# build.rs runs this in the directory for librocksdb.a, where `crate` links to the source of librocksdb-sys and `lz4` to
# the directory of lz4.h. It sets OPTIMIZE and MAX_COMPILERS.
#
# An interrupted build resumes where it stopped. The flags come from the crate's build.rs; compare them after an update.
# This file is part of the cache key, so any edit makes every machine compile RocksDB again.

PER_UNIT := 12
SOURCES := $(filter-out util/build_version.cc,$(shell cat crate/rocksdb_lib_sources.txt))
# Do not add -msse4.2 or -mpclmul. RocksDB does not detect them at run time, and common virtual CPUs lack them.
FLAGS := -std=c++20 $(OPTIMIZE) -fPIC -ffunction-sections -fdata-sections -w -include cstdint \
  -DLZ4=1 -DNDEBUG=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX \
  -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT \
  -Icrate/rocksdb/include -Icrate/rocksdb -Icrate -Ilz4 $(CXXFLAGS)
# Under -Og, GCC 12 cannot inline the functions that xxHash forces inline.
ifeq ($(OPTIMIZE),-Og)
FLAGS += -DXXH_NO_INLINE_HINTS=1
endif

COUNT := $(shell echo $$(( ($(words $(SOURCES)) + $(PER_UNIT) - 1) / $(PER_UNIT) )))
UNITS := $(shell seq $(COUNT))
OBJECTS := $(UNITS:%=unit-%.o) build_version.o

# Each unit waits for the one MAX_COMPILERS before it. Unlike -j, this limits the compilers without leaving the jobserver.
successor = $(filter $(OBJECTS),unit-$(shell echo $$(( $(1) + $(MAX_COMPILERS) ))).o)
$(foreach unit,$(UNITS),$(eval $(call successor,$(unit)): | unit-$(unit).o))

.DEFAULT_GOAL := librocksdb.a

# The library gets an old time. If it were newer than the start of the build, cargo would run build.rs a second time.
librocksdb.a: $(OBJECTS)
	@rm -f $@.new
	@ar crs $@.new $^
	@touch -r crate/Cargo.toml $@.new
	@mv $@.new $@
	@rm -f $^

# Each object is renamed once it is complete, so that make never mistakes a partial file for a finished one.
unit-%.o:
	@printf '$(foreach file,$(wordlist $(shell echo $$(( ($* - 1) * $(PER_UNIT) + 1 ))),$(shell echo $$(( $* * $(PER_UNIT) ))),$(SOURCES)),#include "$(file)"\n)' \
	  | $(CXX) $(FLAGS) -x c++ -c - -o $@.new
	@mv $@.new $@
	@printf '    RocksDB: %d of %d\n' $$(ls unit-*.o | wc -l) $(COUNT) >&2

build_version.o: crate/build_version.cc
	@$(CXX) $(FLAGS) -c $< -o $@.new
	@mv $@.new $@
