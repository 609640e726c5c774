calendarId: office
description: Working days of the office
holidays:
  2027-01-01: New Year
  2027-12-24/2027-12-31: Winter break
workdays: [2027-12-18]
validUntil: 2027-12-31
---
jobId: payroll
description: Close the month, on its last working day
params:
  day: {type: date, default: today}
task:
  labels: {role: db}
  content: echo "closing the month on $PARAM_DAY"
schedule: {cron: '0 16 * * *', timezone: Europe/Berlin, calendar: office, workday: -1}
