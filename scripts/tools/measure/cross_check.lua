-- Builds the requests that wrk sends for cross_check.py. The arguments are the number of reports in a request, the
-- number of slaves, the run number, and a report with placeholders for the run, the slave and the sequence.

local batch_size, slaves, run, template
local sent = 0

function init(arguments)
  batch_size = tonumber(arguments[1])
  slaves = tonumber(arguments[2])
  run = tonumber(arguments[3])
  template = arguments[4]
end

local function next_report()
  sent = sent + 1
  return template:format(run, sent % slaves, math.floor(sent / slaves))
end

function request()
  if batch_size == 1 then
    return wrk.format("POST", nil, nil, next_report())
  end

  local reports = {}
  for index = 1, batch_size do
    reports[index] = next_report()
  end
  return wrk.format("POST", nil, nil, '{"reports":[' .. table.concat(reports, ",") .. "]}")
end
