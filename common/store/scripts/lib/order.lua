-- Keeps the numbered tasks of a step in their order. Redis sorts equal scores by text, in which 10 comes before 2.

-- Returns the score, raised by the smallest possible steps if the id is like <workflow>.<step>.<number>.
-- A step is 1/4096 ms for a time, and larger in the lanes of stage 5.
local function by_number(id, score)
  local number = string.match(id, '%.[^.]+%.(%d%d?%d?%d?%d?)$')
  if not number then
    return score
  end
  local step = 2 ^ (math.floor(math.log(math.abs(score)) / math.log(2)) - 52)
  return string.format('%.17g', score + number * step)
end

return { by_number = by_number }
