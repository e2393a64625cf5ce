-- Routes each record to "store.TEAM" or "archive.TEAM". The script rereads the gate's file by itself, because reloading
-- Fluent Bit would reset its counters.
local GATE = "/var/lib/quartermaster-gate/teams.csv"
local closed_until, read_at = {}, nil

local function read_gate()
    local closed = {}
    local file = io.open(GATE)
    if not file then
        return closed
    end

    for line in file:lines() do
        local team, time = line:match("^(.+),closed,(%d+)$")
        if team then
            closed[team] = tonumber(time)
        end
    end
    file:close()
    return closed
end

function route(tag, timestamp, record)
    local now = os.time()
    if now ~= read_at then
        closed_until, read_at = read_gate(), now
    end

    -- The tag ends with the file's name, POD_NAMESPACE_CONTAINER.log.
    local team = tag:match("_([^_]+)_[^_]+$") or "unknown"
    -- Checking the time reopens the gate even if the agent has stopped.
    local is_closed = (closed_until[team] or 0) > now
    record["route"] = (is_closed and "archive." or "store.") .. team
    return 2, timestamp, record
end
