#!/bin/sh
#SBATCH --licenses=sim@quartermaster:1
#SBATCH --time=2:00:00

# Usage: sbatch job.sh PROGRAM [ARGUMENT ...]
#        sbatch --ntasks=4 job.sh srun PROGRAM [ARGUMENT ...]    (all ranks share one seat)
#
# `exec` lets `seat run` return the seat when Slurm stops the job. `--wait` covers a seat that was taken after Slurm's
# last update, and counts against the time limit.
exec quartermaster seat run sim --wait 20m -- "$@"
