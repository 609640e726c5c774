-- What a step takes from the runs around it.

-- Returns the id of the workflow around a step or a child run, or a false value.
local function outer_of(name)
  local workflow, parent = hmget(space .. name, 'workflow', 'parent')
  return workflow or parent and hmget(space .. 'task:' .. parent, 'workflow')
end

-- Returns for the steps of a workflow:
--   outermost         the id of the outermost run, which was last `asked_at`: created or retried
--   chosen_at         when that run was created, or retried by somebody who has insisted
--   has_piece         one of the runs around them has a piece
--   starts_by_itself  one of them is of a job that a schedule or a leader starts
--   repeats           the nearest with a piece does its work a second time
--   is_provisional    a schedule will ask for the work of that run again
local function of(workflow)
  local key = space .. 'workflow:' .. workflow
  local created, retried, again = hmget(key, 'createdAt', 'workSince', 'again')
  local parent, piece, repeats, provisional = hmget(key, 'parent', 'piece', 'workRepeats', 'workProvisional')
  local outer = parent and hmget(space .. 'task:' .. parent, 'workflow')
  local around = outer and of(outer)
    or { outermost = workflow, asked_at = retried or created, chosen_at = again and retried or created }
  if piece then
    around.has_piece = true
    around.starts_by_itself = around.starts_by_itself or decoded(piece).startsByItself
    around.repeats = repeats
    around.is_provisional = provisional
  end
  return around
end

return { outer_of = outer_of, of = of }
