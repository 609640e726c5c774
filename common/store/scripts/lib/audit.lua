-- Adds entries to the audit log. The `values` of an entry are its fields and values, and begin with `verb` and `ids`.
local Hooks = require 'hooks'

local log = space .. 'audit'
local IDS = 4

-- The `projects` of an entry are separated by spaces.
local function add(values, projects)
  Hooks.created.audit_entry(log, redis.call('XADD', log, '*', unpack(values)), projects)
end

-- Adds an entry for the new tasks or workflows with these ids. They all belong to `project`, which is nil for `default`.
local function add_with_ids(template, ids, project)
  local values = { unpack(template) }
  if values[IDS] ~= '' then
    table.insert(ids, 1, values[IDS])
  end
  values[IDS] = table.concat(ids, ' ')
  if project then
    table.insert(values, 'projects')
    table.insert(values, project)
  end
  add(values, project or '')
end

-- The tasks of one request belong to one project.
local function add_for_created(templates, work, answers)
  local shared_ids, project = {}, nil
  for n, new in ipairs(work) do
    local is_created = answers[n][1] == 'OK'
    if is_created and templates[new.id] then
      add_with_ids(templates[new.id], { new.id }, new.project)
    elseif is_created then
      table.insert(shared_ids, new.id)
      project = new.project
    end
  end
  if shared_ids[1] then
    add_with_ids(templates[''], shared_ids, project)
  end
end

-- Adds the entries for those tasks or workflows in `work` whose answer is OK. `encoded` is '' if nothing is audited.
-- Otherwise it is JSON, which maps an id to the values of its entry, or '' to those of one entry for all.
-- A broken log must not refuse work, so each OK then gets the third value UNAUDITED, and the caller tries again later.
local function record(encoded, work, answers)
  if encoded == '' or pcall(add_for_created, cjson.decode(encoded), work, answers) then
    return
  end
  for _, answer in ipairs(answers) do
    if answer[1] == 'OK' then
      table.insert(answer, 'UNAUDITED')
    end
  end
end

return { add = add, record = record }
