#!/bin/sh
# shellcheck shell=dash
# The runc of a small lab host. It adds 500 to the oom_score_adj of a new container, like oomShift in units.go.
set -eu
previous=''
for argument; do
	if [ "$previous" = --bundle ]; then
		config=$argument/config.json
		score=$(sed -n 's/.*"oomScoreAdj":\(-\{0,1\}[0-9]*\).*/\1/p' "$config")
		shifted=$((${score:-0} + 500))
		shifted=$((shifted < 0 ? 0 : shifted > 1000 ? 1000 : shifted))
		if [ -n "$score" ]; then
			sed -i "s/\"oomScoreAdj\":$score/\"oomScoreAdj\":$shifted/" "$config"
		else
			echo "$shifted" >/proc/self/oom_score_adj # the steps of a build inherit theirs
		fi
	fi
	previous=$argument
done
exec "$0.real" "$@"
