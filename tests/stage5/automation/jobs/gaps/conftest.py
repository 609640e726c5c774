from tests.stage5.automation.jobs.flows import conftest, nesting

flows, office = conftest.flows, nesting.office
